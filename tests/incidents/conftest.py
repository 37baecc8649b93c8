def pytest_configure(config):
    config.addinivalue_line("markers", "quick: the drills of the gate, which need no JVM")
