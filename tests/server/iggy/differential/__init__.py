"""The same seeded calls on Apache's server and on the Iggy listener of the embedded log (README.md)."""
