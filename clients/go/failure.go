package nixie

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"
)

const (
	maxErrorBytes = 4096
	// The server shortens a trace to 32 KiB and keeps the frames that matter. These limits only bound the request.
	maxLineBytes   = 8 << 10
	maxDetailBytes = 128 << 10
	maxDumpBytes   = 64 << 20
)

// The server would take these frames for the application's if the module is not in the module cache.
var libraryFrames = regexp.MustCompile(`(?m)^(created by )?nixie\.internal/nixie\..*\n\t.*\n?`)

// failure holds the error fields of the HTTP API.
type failure struct {
	Class  string `json:"error_class,omitempty"`
	Error  string `json:"error,omitempty"`
	Detail string `json:"detail,omitempty"`
}

// panicError is a recovered panic, or a call of runtime.Goexit.
type panicError struct{ text, stack string }

func (e *panicError) Error() string { return "panic: " + e.text }

// protect passes the result of the job to done, even if the job panics or ends its goroutine.
func protect(job func() error, done func(error)) {
	var err error
	returned := false
	defer func() {
		if value := recover(); !returned {
			text := "the goroutine exited"
			if value != nil {
				text = truncate(fmt.Sprint(value), maxErrorBytes)
			}
			err = &panicError{text, string(debug.Stack())}
		}
		done(err)
	}()
	err = job()
	returned = true
}

// describe names the outermost error that is not a generic wrapper. A stack comes from a panic, or from an error that prints one for %+v.
func describe(err error) (result failure) {
	var recovered *panicError
	defer func() { _ = recover() }() // Unwrap can panic, as for a nil pointer in an interface
	result = failure{Class: "error", Error: truncate(fmt.Sprint(err), maxErrorBytes)}
	if errors.As(err, &recovered) {
		return failure{"panic", recovered.text, detail(recovered.Error() + "\n\n" + recovered.stack)}
	}
	var formatter fmt.Formatter
	if errors.As(err, &formatter) {
		result.Detail = detail(fmt.Sprintf("%+v", formatter))
	}
	if name := typeName(err); name != "" {
		result.Class = name
	}
	if result.Error == "" {
		result.Error = result.Class
	}
	return result
}

func typeName(err error) string {
	name := strings.TrimPrefix(fmt.Sprintf("%T", err), "*")
	if !strings.HasPrefix(name, "errors.") && !strings.HasPrefix(name, "fmt.") && name != "nixie.permanentError" {
		return name
	}
	wrapped := []error{errors.Unwrap(err)}
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		wrapped = joined.Unwrap()
	}
	for _, inner := range wrapped {
		if inner == nil {
			continue
		}
		if name := typeName(inner); name != "" {
			return name
		}
	}
	return ""
}

func detail(trace string) string {
	lines := strings.Split(trace, "\n")
	for i, line := range lines {
		lines[i] = truncate(line, maxLineBytes)
	}
	trace = strings.Join(lines, "\n")
	if len(trace) > maxDetailBytes {
		trace = trace[:maxDetailBytes/2] + " ... " + trace[len(trace)-maxDetailBytes/2:]
	}
	return declareApplication(libraryFrames.ReplaceAllString(trace, ""))
}

// truncate may cut a character, which encoding/json then replaces.
func truncate(text string, maxBytes int) string {
	return text[:min(len(text), maxBytes)]
}

// goroutineHeader returns the start of the calling goroutine's entry in a dump, such as "goroutine 7 ".
func goroutineHeader() []byte {
	buffer := make([]byte, 32)
	header, _, _ := bytes.Cut(buffer[:runtime.Stack(buffer, false)], []byte("["))
	return header
}

// stackOf returns the stack of another goroutine, or "" if it has ended. The runtime offers that only as a dump of all goroutines.
func stackOf(header []byte) string {
	for size := 256 << 10; size <= maxDumpBytes; size *= 4 {
		dump := make([]byte, size)
		length := runtime.Stack(dump, true)
		if length == size {
			continue
		}
		for _, stack := range bytes.Split(dump[:length], []byte("\n\n")) {
			if bytes.HasPrefix(stack, header) {
				return detail(string(stack))
			}
		}
		break
	}
	return ""
}
