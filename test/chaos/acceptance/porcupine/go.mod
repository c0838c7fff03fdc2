// Pins the linearizability checker. To update it: go get github.com/anishathalye/porcupine@VERSION

module logloom/porcupine

go 1.27.0

require github.com/anishathalye/porcupine v1.3.1
