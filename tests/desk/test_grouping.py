"""Muting and merging a cause in the console."""


def test_mute_and_merge(browser, serve):
    browser.run("grouping.muteAndMerge", serve())
