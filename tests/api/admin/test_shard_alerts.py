"""The cluster alerts keep shards apart that share a Prometheus job and their node names."""
import pytest

from lib.alert_rules import firing

UP = "1+0x30"


def shard(name, is_labelled=False, behind="0+0x30", **nodes):
    labels = f'job="nixie",instance="{name}:8072"' + (f',shard="{name}"' if is_labelled else "")
    return {f"nixie_cluster_epoch{{{labels}}}": UP, f'nixie_cluster_behind_bytes{{{labels},node="b"}}': behind,
            **{f'nixie_cluster_node_up{{{labels},node="{node}"}}': nodes.get(node, UP) for node in "abc"}}


@pytest.mark.parametrize("values, expected", [(UP, set()), ("1+0x5 0+0x24", {"NixieNodeAway"})])
def test_another_shard_does_not_hide_a_lost_node(tmp_path, values, expected):
    behind = "0+0x30" if values == UP else "9000000000+0x30"  # a lost node is not also reported as behind
    assert firing(tmp_path, shard("billing", b=values, behind=behind) | shard("shop"), 30) == expected


def test_a_label_keeps_a_shard_together_when_its_target_changes(tmp_path):
    before = {series.replace("billing:", "former:"): "1+0x5 stale" for series in shard("billing", True)}
    after = {series: "_x6 0+0x24" if 'node="c"' in series else "_x6 1+0x24" for series in shard("billing", True)}
    assert firing(tmp_path, before | after | shard("shop", True), 30) == {"NixieNodeAway"}


@pytest.mark.parametrize("values, expected", [("1+0x5 0+0x24", {"NixieNodeAway"}), ("1+0x5 0+0x5 stale", set())], ids=["absent", "removed"])
def test_a_removed_node_is_not_reported(tmp_path, values, expected):
    assert firing(tmp_path, shard("billing", b=values), 30) == expected
