"""Runs a workload in rounds until SIGTERM, and prints the lines that failovers.ts expects."""

import json
import os
import signal
import traceback


def note_run(name):
    """Counts a run of a job outside the store."""
    with open(os.environ["LEDGER"], "a") as ledger:
        ledger.write(f"ran {name}\n")


def run_in_rounds(name, one_round, check=lambda rounds: None):
    stops = []
    signal.signal(signal.SIGTERM, lambda *_: stops.append(True))
    try:
        rounds = 0
        while not stops:
            rounds += 1
            one_round(rounds)
            print(f"round {name}", flush=True)
        check(rounds)
        print(f"ok {name}", flush=True)
    except Exception:
        print(f"failed {name}: {json.dumps(traceback.format_exc())}", flush=True)
