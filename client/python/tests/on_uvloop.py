"""Run a check as on_loop.py does, in the loop of uvicorn: python on_uvloop.py cases.py ARGUMENTS"""

import asyncio
import runpy

import uvloop

asyncio.set_event_loop_policy(uvloop.EventLoopPolicy())
runpy.run_module("on_loop")
