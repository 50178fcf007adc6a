"""What a release has stored opens whole in every later release.

Each folder in `samples` is named after the commit whose code wrote its files, or after the format that it introduces.
Never edit these files. If you change a format, add a sample that the new code has written, and keep the tests of the
old samples.
"""
