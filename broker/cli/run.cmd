@node "%~dp0logloom.cjs" %*
