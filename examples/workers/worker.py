#!/usr/bin/python3
"""A worker in Python: worker.py URL QUEUE. A copy outside this folder needs the library: pip install ./clients/nixie-queue"""
import sys

import nixie


def handle(message: nixie.Message) -> None:  # your work goes here; doing it twice must do no harm
    letter = message.json()
    print(f"to {letter['to']}: {letter['text']}", flush=True)


nixie.Worker(sys.argv[2], handle, client=nixie.Client(sys.argv[1]), permanent=ValueError).run()
