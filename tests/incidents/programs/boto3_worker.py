import json
import logging
import os
import threading

import boto3
import nixie
from shop import handle

sqs = boto3.client("sqs", endpoint_url=os.environ["NIXIE_SERVER"])
url = os.environ["QUEUE_URL"]
slots = threading.Semaphore(8)


def process(message):
    try:
        with nixie.hooks.sqs(url, message):
            handle(json.loads(message["Body"]))
    except Exception as error:
        logging.error("the message returns after its visibility timeout: %s", error)
    else:
        sqs.delete_message(QueueUrl=url, ReceiptHandle=message["ReceiptHandle"])
    finally:
        slots.release()


while True:
    for message in sqs.receive_message(QueueUrl=url, MaxNumberOfMessages=10, WaitTimeSeconds=20).get("Messages", []):
        slots.acquire()
        threading.Thread(target=process, args=[message]).start()
