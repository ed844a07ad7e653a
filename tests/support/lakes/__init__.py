"""Build lakes once, copy them, age or damage them, and compare them."""
