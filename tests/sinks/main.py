"""Runs the tests in this directory, or those whose names contain an argument."""
import pathlib
import sys
import unittest

loader = unittest.TestLoader()
loader.testNamePatterns = [f"*{name}*" for name in sys.argv[1:]] or None
result = unittest.TextTestRunner(sys.stdout, verbosity=2).run(loader.discover(str(pathlib.Path(__file__).parent)))
failed = len(result.failures) + len(result.errors)
print(f"{max(result.testsRun - failed, 0)} passed, {failed} failed")
sys.exit(failed > 0 or result.testsRun == 0)
