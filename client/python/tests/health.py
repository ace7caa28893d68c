"""Print the result of a health check of each URL in the arguments."""

import sys

import doozer

for url in sys.argv[1:]:
    try:
        doozer.HealthCheck.http(url).run(60)
        print("healthy")
    except (RuntimeError, ValueError) as why:
        print(why)
