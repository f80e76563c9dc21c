"""`bench/run --bystander`: three small clients beside one heavy neighbour (../README.md). It builds
on ../compare.

rows        the neighbours, and the servers that have them
sites       the servers of a row, and their topics
clients     the bystander
controls    use the disk and Iggy without the broker
readers, writers, crowds, chores
            the neighbours; work has the parts that they share
children    the processes in which the bystander and a neighbour run
machine     CPU time, disk and pressure during a run
goal        the figures of a row, and the verdict
report      text and Markdown
"""
