"""Stage 2: create the plan of each distinct put, and arrange the plans for the kernel."""
