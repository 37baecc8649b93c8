"""A redrive of causes in several queues, in the console."""


def test_redrive_listed_causes(browser, serve):
    browser.run("across_queues.redriveListedCauses", serve())
