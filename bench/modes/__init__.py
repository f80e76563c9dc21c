"""The modes of bench/run beside the comparison. The table in ../run lists them.

A mode is a module with `run(options)`. Its docstring is its method, which `bench/run --MODE --help` prints.
It measures with compare.method, and prints with `rows`.
"""
