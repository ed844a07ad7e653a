"""The long-run share of each route, for stated puts or a lake's traffic."""
