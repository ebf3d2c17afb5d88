"""Exits with 0 if this interpreter can import pytest."""
import importlib.util
import sys

sys.exit(importlib.util.find_spec("pytest") is None)
