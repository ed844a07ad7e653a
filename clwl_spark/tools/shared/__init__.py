"""What several tools need: replays, expected shares, loads, and the MQSC interpreter."""
