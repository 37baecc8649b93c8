"""In a narrow terminal, errors and the titles of causes keep the words that tell them apart."""
import pytest
from deadtools import bury
from lib.terminal import shown, width

JACKSON = "com.fasterxml.jackson.databind.exc."
PREFIX = "could not process the order because the request to the payment gateway of the tenant"
CASES = {
    "packages": [(JACKSON + name, "cannot read the order from the request body", [name])
                 for name in ("UnrecognizedPropertyException", "MismatchedInputException")],
    "only packages": [(f"com.shop.{name}.Failure", PREFIX, [name]) for name in ("billing", "shipping")],
    "long prefix": [("Error", f"{PREFIX} {end}", ["Error", end]) for end in ("timed out", "was refused")],
    "two differences": [(error, f"{PREFIX} {end}", [error, end]) for error in ("Timeout", "Refusal") for end in ("failed early", "hung later")],
    "long class": [(f"PaymentGatewayAuthorizationRequestHandler{name}Exception", PREFIX, [name]) for name in ("Declined", "Expired")],
    "no spaces": [("Error", "注文を処理できませんでした" * 3 + end, [end]) for end in ("在庫", "決済")],
}


@pytest.mark.parametrize("case", CASES)
def test_causes_can_be_told_apart(cli, case):
    cli.queue = cli.queue[-12:]
    for error, text, _ in CASES[case]:
        bury(cli, 1, error=error, text=text)
    for command, columns in (("groups", 80), ("groups", 120), ("dead", 120)):
        rows = shown(cli, command, cli.queue, "-q", columns=columns)[1:]
        assert max(map(width, rows)) <= columns
        for _, _, words in CASES[case]:
            assert sum(all(word in row for word in words) for row in rows) == 1, rows


def test_the_type_of_a_plain_go_error_gives_way(cli):
    bury(cli, 1, error="*errors.errorString", text=PREFIX)
    row = shown(cli, "dead", cli.queue, "-q", columns=120)[1]
    assert "could not process" in row and "errorString" not in row


def test_a_title_that_fits_and_a_pipe_are_not_shortened(cli):
    bury(cli, 1, error=JACKSON + "MismatchedInputException", text="no order")
    title = JACKSON + "MismatchedInputException: no order"
    assert title in shown(cli, "groups", cli.queue, columns=250)[1]
    assert title in cli.run("groups", cli.queue).stdout
