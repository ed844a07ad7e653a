"""What `daily.py` calls for each step. Most steps are also commands of their own.

The job takes `settings.JobSettings`, and returns `result.DailyResult`. These modules store nothing
themselves: each calls the folder of its step, and then refreshes what depends on it.

    step               modules here
    ingest             topology, which passes dumps to archive and tables to topology_tables
    validate           validate
    load               load
    route              route
    restate            restate
    summary            summary, judged_puts
    validate outcomes  outcome_gates
    publish            publish, which also takes the job's verdict from the findings
    report             report

Options and terminal text are in `cli`, which also passes in what the job needs of the tools:
assertions and the report's page.
"""
