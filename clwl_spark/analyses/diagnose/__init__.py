"""Find out why messages do not arrive, from any mix of evidence."""
