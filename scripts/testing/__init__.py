"""The implementation of scripts/test and scripts/release_check."""
