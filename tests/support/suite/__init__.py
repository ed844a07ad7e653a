"""The tiers of the test suite, and the tools that measure and extend it."""
