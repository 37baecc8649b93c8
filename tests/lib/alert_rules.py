"""The shipped alert rules, evaluated by Prometheus."""
import json
import re
import subprocess

from lib.server import ROOT

ALERTS = ROOT / "dist" / "alerts.yml"
RULES = ALERTS.read_text()
NAMES = re.findall(r"- alert: (\w+)\n", RULES)


def firing(tmp_path, values, minute):
    """The alerts that fire in this minute."""
    checks = [{"expr": f'count(ALERTS{{alertname="{name}",alertstate="firing"}}) or vector(0)', "eval_time": f"{minute}m",
               "exp_samples": [{"labels": "{}", "value": 0}]} for name in NAMES]
    tests = {"rule_files": [str(ALERTS)], "evaluation_interval": "1m",
             "tests": [{"interval": "1m", "input_series": [{"series": s, "values": v} for s, v in values.items()], "promql_expr_test": checks}]}
    file = tmp_path / f"test{minute}.yml"
    file.write_text(json.dumps(tests))  # which is YAML
    done = subprocess.run(["promtool", "test", "rules", file], capture_output=True, text=True, timeout=120)
    said = done.stdout + done.stderr
    found = re.findall(r'alertname=\\?"(\w+)\\?"', said)
    assert (done.returncode == 0) == (not found), said
    return set(found)
