"""Python imports this at its start if the folder is in PYTHONPATH. The client's pauses and its order of nodes then follow the test's seed."""

import os
import random

if seed := os.environ.pop("TEST_SEED", None):  # child processes must not draw the same numbers
    random.seed(seed)
