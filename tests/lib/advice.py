"""Reads the doctor's advice as an operator would."""
import re


def alternatives(fix):
    """For "set a: 1 and b: {}, or c: 2", returns the arguments of `nixie queues` for each alternative that names settings."""
    settings = (re.findall(r"([\w.]+): (\{.*?\}|\[.*?\]|[^\s,;]+)", alternative) for alternative in fix.split(", or "))
    return [[f"--set={name}={value}" for name, value in pairs] for pairs in settings if pairs]
