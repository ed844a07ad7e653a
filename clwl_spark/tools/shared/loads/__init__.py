"""The load on each host and channel, hour by hour, under a failure or a change.

`traffic.py` counts the puts of each hour, and `scenarios.py` passes them along their paths, with
the arithmetic of `circuit.py`. `rotation.py` corrects the shares of queues that compete for
channels. `handles.py` finds how far bindings can move a load from them, and `order.py` how far the
order of the puts can. The load that the hosts really had is the view `host_load`.
"""
