"""A redrive that waits for a deployment, in the console."""


def test_redrive_when_deployed(browser, serve):
    browser.run("deployment.redriveWhenDeployed", serve())
