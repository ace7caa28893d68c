package render

import "fmt"

// warnf notes an oddity that does not stop the current Execute.
func (l *Files) warnf(format string, args ...any) {
	l.warnings = append(l.warnings, fmt.Sprintf(format, args...))
}

// NewWarnings returns the warnings of the latest Execute, except those that were
// already there at the previous call.
func (t *Template) NewWarnings() (warnings []string) {
	before := t.reported
	t.reported = make(map[string]bool)
	for _, warning := range t.files.warnings {
		if !before[warning] && !t.reported[warning] {
			warnings = append(warnings, warning)
		}
		t.reported[warning] = true
	}
	return warnings
}
