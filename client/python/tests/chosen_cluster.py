"""Write a file in the cluster that the environment names: python chosen_cluster.py PATH"""

import sys

import doozer

with doozer.Client.from_file(timeout=60) as db:
    db.set(sys.argv[1], "written")
