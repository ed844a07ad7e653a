"""The step `restate`: route past messages again, after late or removed input."""
