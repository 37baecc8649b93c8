package nixie

// "go install MODULE@VERSION" builds a program in the module cache, where the server would take its frames for a library's.

import (
	"regexp"
	"runtime/debug"
	"strings"
	"sync"
)

var declaration = regexp.MustCompile(`\A(nixie-task .*\n)?(nixie-(application|host) .*\n)+`)

// mainModuleFolder matches the main module's folder in a frame, if that folder has a version. It is nil without build information.
var mainModuleFolder = sync.OnceValue(func() *regexp.Regexp {
	info, ok := debug.ReadBuildInfo()
	if !ok || info.Main.Path == "" {
		return nil
	}
	name := regexp.QuoteMeta(info.Main.Path + "@" + info.Main.Version)
	// The cache writes "A" as "!a", but -trimpath does not.
	cached := regexp.MustCompile(`[A-Z]`).ReplaceAllStringFunc(name, func(letter string) string { return "!" + strings.ToLower(letter) })
	return regexp.MustCompile(`(?m)^\t((?:.*/)?(?:` + name + `|` + cached + `)/)`)
})

// declareApplication puts the folder of an installed main module before a trace. Other traces stay as they are.
func declareApplication(trace string) string {
	if pattern := mainModuleFolder(); pattern != nil {
		if match := pattern.FindStringSubmatch(trace); match != nil {
			return "nixie-application " + match[1] + "\n" + trace
		}
	}
	return trace
}

func withoutDeclaration(detail string) string {
	return declaration.ReplaceAllString(detail, "$1")
}
