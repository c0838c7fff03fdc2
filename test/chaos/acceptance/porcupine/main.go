// Checks a history of table calls for linearizability. Reads a JSON array of calls (see ../porcupine.ts), and prints
// the key groups whose calls are not linearizable as a JSON array. It has no timeout, so every group gets a verdict.
package main

import (
	"encoding/json"
	"log"
	"math"
	"os"
	"slices"

	"github.com/anishathalye/porcupine"
)

// The values of a group's keys. The empty string is an absent row.
type rows [3]string

type call struct {
	Kind, Outcome, Value, Expected string
	Group, Key                     int
	Rows                           rows
	Begin, End                     int64
}

func step(state, input, _ any) (bool, any) {
	now, c := state.(rows), input.(call)
	switch c.Kind {
	case "get":
		return now[c.Key] == c.Value, now
	case "list":
		return now == c.Rows, now
	case "compare-and-set":
		if now[c.Key] != c.Expected {
			return c.Outcome != "ok", now
		}
		fallthrough
	case "put", "delete":
		now[c.Key] = c.Value
		return c.Outcome != "conflict", now
	}
	panic("unknown kind of call: " + c.Kind)
}

func main() {
	var calls []call
	if err := json.NewDecoder(os.Stdin).Decode(&calls); err != nil {
		log.Fatal(err)
	}
	groups := map[int][]porcupine.Operation{}
	for _, c := range calls {
		// The write may take effect at any later time. After all other calls, that is the same as never.
		if c.Outcome == "unknown" {
			c.End = math.MaxInt64
		}
		groups[c.Group] = append(groups[c.Group], porcupine.Operation{Input: c, Call: c.Begin, Return: c.End})
	}
	model := porcupine.Model{Init: func() any { return rows{} }, Step: step}
	illegal := []int{}
	for group, history := range groups {
		if !porcupine.CheckOperations(model, history) {
			illegal = append(illegal, group)
		}
	}
	slices.Sort(illegal)
	if err := json.NewEncoder(os.Stdout).Encode(illegal); err != nil {
		log.Fatal(err)
	}
}
