"""Seeded random clusters and traffic, for comparisons with the reference router."""
