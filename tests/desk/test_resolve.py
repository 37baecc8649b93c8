"""Resolving a cause in the console."""


def test_resolve(browser, serve):
    browser.run("resolve.resolveCause", serve())
