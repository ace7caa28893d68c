package main

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// language says which checkers read a file.
type language int

const (
	unchecked language = iota
	python
	javaScript // and TypeScript
	shell
	workflow // of GitHub Actions
)

// file is a file of the repository. Its path begins at the top.
type file struct {
	path     string
	language language
}

// languageOf returns the language of a file by its ending, or by the interpreter in its first line.
func languageOf(name, firstLine string) language {
	switch path.Ext(name) {
	case ".py", ".pyi":
		return python
	case ".js", ".mjs", ".cjs", ".jsx", ".ts", ".mts", ".cts", ".tsx":
		return javaScript
	case ".sh", ".bash":
		return shell
	case ".yml", ".yaml":
		if path.Dir(name) == ".github/workflows" {
			return workflow
		}
	}

	if interpreter, ok := strings.CutPrefix(firstLine, "#!"); ok {
		for word := range strings.FieldsSeq(interpreter) {
			switch path.Base(word) {
			case "python", "python3":
				return python
			case "sh", "bash", "dash":
				return shell
			}
		}
	}
	return unchecked
}

// testPath matches the paths of tests and their data.
var testPath = regexp.MustCompile(`(^|/)(tests/|testdata/|test_[^/]*$)|[_.]test\.\w+$`)

// checker is a linter or a type checker.
type checker struct {
	program    string
	language   language
	sourceOnly bool // tests need no types

	// check returns an error if the files have faults, together with the text that names them.
	check func(ctx context.Context, paths []string) (findings string, err error)
}

func checkers() []checker {
	return []checker{
		{"ruff", python, false, command("ruff", "check", "--no-cache")},
		{"mypy", python, true, checkPythonTypes},
		{"biome", javaScript, false, command("biome", "lint", "--error-on-warnings", "--colors=off")},
		{"tsc", javaScript, true, checkScriptTypes},
		{"shellcheck", shell, false, command("shellcheck")},
		{"actionlint", workflow, false, command("actionlint")},
	}
}

// findMissing returns the name of what c needs and the machine lacks, or "".
func (c checker) findMissing() string {
	if _, err := exec.LookPath(c.program); err != nil {
		return c.program
	}
	if c.program == "tsc" {
		if _, err := os.Stat(filepath.Join(typesFolder(), "node")); err != nil {
			return "tsc with @types/node"
		}
	}
	return ""
}

// typesFolder returns where `make tools` installs the types of Node.js: next to tsc.
func typesFolder() string {
	tsc, _ := exec.LookPath("tsc") // findMissing has found it
	return filepath.Join(tsc, "../../lib/node_modules/@types")
}

// selectPaths returns the paths of the files that c reads.
func (c checker) selectPaths(files []file) (paths []string) {
	for _, f := range files {
		if f.language == c.language && !(c.sourceOnly && testPath.MatchString(f.path)) {
			paths = append(paths, f.path)
		}
	}
	return paths
}

// command returns a check that runs a program with flags, followed by the paths.
func command(program string, flags ...string) func(context.Context, []string) (string, error) {
	return func(ctx context.Context, paths []string) (string, error) {
		out, err := exec.CommandContext(ctx, program, slices.Concat(flags, paths)...).CombinedOutput()
		return string(out), err
	}
}

// checkPythonTypes runs mypy. It reads the types of the files that paths import, and reports no
// faults in those.
func checkPythonTypes(ctx context.Context, paths []string) (string, error) {
	return command("env", "MYPYPATH=client/python/src", "mypy", "--strict", "--allow-untyped-calls",
		"--follow-imports=silent", "--explicit-package-bases", "--cache-dir="+os.DevNull)(ctx, paths)
}

// checkScriptTypes runs tsc with the settings of the client for TypeScript. JavaScript has its
// types in JSDoc comments.
func checkScriptTypes(ctx context.Context, paths []string) (findings string, err error) {
	settings, err := scriptSettings(paths)
	if err != nil {
		return "", err
	}
	f, err := os.CreateTemp("", "tsconfig-*.json")
	if err != nil {
		return "", err
	}
	defer os.Remove(f.Name())
	if err := errors.Join(json.NewEncoder(f).Encode(settings), f.Close()); err != nil {
		return "", err
	}

	out, err := command("tsc", "--pretty", "false", "--project")(ctx, []string{f.Name()})
	findings = withoutOtherScripts(out, paths)
	if out != "" && findings == "" {
		return "", nil
	}
	return findings, err
}

// scriptSettings returns the content of a tsconfig.json that checks these files.
func scriptSettings(paths []string) (map[string]any, error) {
	top, err := os.Getwd()
	if err != nil {
		return nil, err
	}

	var files []string
	for _, p := range paths {
		files = append(files, filepath.Join(top, p))
	}
	client := filepath.Join(top, "client/typescript")
	options := map[string]any{
		"noEmit": true, "allowJs": true, "checkJs": true, "skipLibCheck": true, "rootDir": top,
		"module": "preserve", "moduleResolution": "bundler",
		"paths": map[string][]string{"doozer-client": {client + "/src/index.ts"}},
		"types": []string{"node"}, "typeRoots": []string{typesFolder()},
	}
	return map[string]any{
		"extends": client + "/tsconfig.json", "include": []string{}, "files": files, "compilerOptions": options,
	}, nil
}

// scriptFinding matches a finding of tsc in a script, with its indented details.
var scriptFinding = regexp.MustCompile(`(?m)^(\S.*\.[cm]?[jt]sx?)\(\d+,\d+\): .*\n(?: .*\n)*`)

// withoutOtherScripts removes the findings of tsc in scripts other than paths. tsc also checks the
// files that paths import, and those may be exempt.
func withoutOtherScripts(findings string, paths []string) string {
	return scriptFinding.ReplaceAllStringFunc(findings, func(finding string) string {
		if slices.Contains(paths, scriptFinding.FindStringSubmatch(finding)[1]) {
			return finding
		}
		return ""
	})
}
