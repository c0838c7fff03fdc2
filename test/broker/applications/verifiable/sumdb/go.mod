// Pins the independent verifier. To update it: go get golang.org/x/mod@VERSION

module logloom/sumdb

go 1.27.0

require golang.org/x/mod v0.20.0
