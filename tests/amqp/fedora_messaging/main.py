"""The command `fedora-messaging`, with a callback that has a bug. It appends each order that it has processed to the file `ledger`."""
import sys


def handle(received):
    with open("ledger", "a") as ledger:
        ledger.write(f"{received.body['order']}\n")


def publish():
    from fedora_messaging import api, message

    for order in range(40):
        api.publish(message.Message(topic="orders", body={"no order": order} if order == 5 else {"order": order}))


def consume():
    from fedora_messaging import cli  # installs another reactor than `api` does

    cli.cli(["consume", "--callback", "__main__:handle"])


{"publish": publish, "consume": consume}[sys.argv[1]]()
