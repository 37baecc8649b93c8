"""Dialogs whose message changes while they are open."""


def test_refused_edit_stays_open(browser, serve):
    browser.run("conflicts.refusedEditStaysOpen", serve())
