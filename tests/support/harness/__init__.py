"""What chooses and runs the tests.

tiers         the tier, build and name that a test's markers give it
schedule      which tests share a worker, and the time budget of --long
plugin        both as options and hooks of pytest
inconclusive  the result of a test that a foreign program has stopped
costs         the CPU time of phases and files
wheels        the tests that ./test leaves out where Iggy's SDK has no wheel
versions      the tests that --apache leaves out for the version of its server
gates         the gate or the rotating group of each test
rotation      the age of their last passes, for --oldest
arguments     the command line of ./test
command       ./test
"""
