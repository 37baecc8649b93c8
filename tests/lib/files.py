"""Copies the project's files in a step of the release check, which covers those that are no inputs of the step with sockets."""
import os
import shutil


def copy_input(source, target):
    """A `copy_function` for shutil.copytree that omits the covered files."""
    if os.path.isfile(source):
        shutil.copy2(source, target)
