// Sends the requests of a plan (see http-clients.long.test.ts) with the default client of Go's net/http.
package main

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func main() {
	for _, line := range strings.Split(string(must(os.ReadFile(os.Args[1]))), "\n") {
		fields := strings.Split(line, "\t")
		mode, method := fields[0], "POST"
		var body io.Reader = bytes.NewReader(must(os.ReadFile(fields[2])))
		switch mode {
		case "get", "events":
			method, body = "GET", nil
		case "chunked":
			// The length of this reader is unknown.
			body = io.MultiReader(body)
		}
		request := must(http.NewRequest(method, fields[1], body))
		switch mode {
		case "expect":
			request.Header.Set("Expect", "100-continue")
		case "events":
			request.Header.Set("Accept", "text/event-stream")
		}
		response := must(http.DefaultClient.Do(request))
		must(io.Copy(must(os.Create(fields[3])), response.Body))
		response.Body.Close()
		fmt.Println(response.StatusCode)
	}
}
