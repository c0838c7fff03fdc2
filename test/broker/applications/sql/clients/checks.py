"""What the checks of Python clients share. Each check runs where it is defined, and prints one line."""

import traceback


def check(function):
    name = function.__name__.replace("_", " ")
    try:
        function()
        print("ok", name)
    except Exception:
        print("FAILED", name, traceback.format_exc())


def equal(actual, expected):
    assert actual == expected, f"{actual!r} is not {expected!r}"


def raises(error, function, *args, **options):
    try:
        function(*args, **options)
    except error as caught:
        return caught
    raise AssertionError(f"no {error.__name__}")
