"""Output: terminal text, HTML, diagrams, SQL views and metrics."""
