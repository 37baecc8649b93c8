"""The console's alert form, against a local receiver."""
from lib.webhooks import Endpoint


def test_alert_form(browser, serve):
    with Endpoint(status=200) as endpoint:
        client = serve("--pager", f"teams:{endpoint.url}/default")
        browser.run("alerts.alertForm", client, receiver=endpoint.url, setStatus=lambda status: setattr(endpoint, "status", status),
                    paths=lambda: [request.path for request in endpoint.received])


def test_inherited_alerts(browser, serve):
    with Endpoint(status=200) as endpoint:
        client = serve("--pager", f"json:{endpoint.url}/pager", "--chat", f"slack:{endpoint.url}/chat")
        browser.run("alerts.inheritedAlerts", client, receiver=endpoint.url, paths=lambda: [request.path for request in endpoint.received])
