#!/bin/sh
# Prints the partition and the offset of each record until it is killed. rack-reader.sh BOOTSTRAP TOPIC RACK
exec kcat -C -E -u -b "$1" -t "$2" -X "client.rack=$3" -o beginning -f '%p %o\n'
