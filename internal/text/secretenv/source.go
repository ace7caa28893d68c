package secretenv

import (
	"os"
	"path/filepath"

	"github.com/ha/doozer/internal/text/textfile"
)

// Source is the file from which a running program has its secret. A secret manager can replace that file
// at any time. Any goroutine may use a Source.
type Source struct {
	variable, path string
	isFirst        func(secret string) bool // a function, because fmt cannot look into it
}

// SourceOf returns the file that holds secret, the result of Presented for the same environment. It returns
// nil if there is no such file, or if the file is a pipe, which can be read only once.
//
// A variable overrides its file. But if both have the same secret, the file is the source of the variable:
// a parent doozer process sets both.
func SourceOf(getenv func(string) string, secret string) *Source {
	for _, variable := range presentedVariables() {
		isSet, path := getenv(variable) != "", textfile.Value(getenv(variable+fileSuffix))
		if !isSet && path == "" {
			continue
		}
		path, err := filepath.Abs(path) // the program may change its directory
		if info, statErr := os.Stat(path); err != nil || statErr == nil && !info.Mode().IsRegular() {
			return nil
		}
		s := &Source{variable, path, func(other string) bool { return other == secret }}
		if isSet {
			if inFile, err := s.Read(); err != nil || inFile != secret {
				return nil
			}
		}
		return s
	}
	return nil
}

// Gave reports whether secret is the one that the file had when the program started. s may be nil.
func (s *Source) Gave(secret string) bool { return s != nil && secret != "" && s.isFirst(secret) }

// Read returns the secret that the file has now.
func (s *Source) Read() (string, error) {
	line, err := readLine(s.path)
	if err != nil {
		return "", err
	}
	return meantBy(s.variable, line)
}

// Environ returns the change of the environment that gives a child process the secret that the file has
// now. There is none if the file is unusable. s may be nil.
func (s *Source) Environ() []string {
	if s == nil {
		return nil
	}
	secret, err := s.Read()
	if err != nil {
		return nil
	}
	return []string{s.variable + "=" + secret}
}
