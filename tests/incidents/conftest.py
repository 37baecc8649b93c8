def pytest_configure(config):
    config.addinivalue_line("markers", "quick: the drills of the gate, which cover every incident and need no JVM")
