"""The rows of bench/check_growth, in a module for each subject."""
