"""The transformation: messages and state in; outcomes, hops and state out. It needs no lake."""
