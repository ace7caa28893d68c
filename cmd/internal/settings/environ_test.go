package settings

import (
	"os"
	"strings"
	"testing"
)

func TestMeantVariable(t *testing.T) {
	for name, want := range map[string]string{
		"DOOZER_RWSECERT":       "DOOZER_RWSECRET",
		"DOOZER_RW_SECRET":      "DOOZER_RWSECRET",
		"DOOZER_SECRET":         "DOOZER_RWSECRET",
		"doozer_rwsecret":       "DOOZER_RWSECRET",
		"DOZER_RWSECRET":        "DOOZER_RWSECRET",
		"\ufeffDOOZER_RWSECRET": "DOOZER_RWSECRET",
		"DOOZER_RO_SECRET":      "DOOZER_ROSECRET",
		"DOOZER_RWSECRET_FLIE":  "DOOZER_RWSECRET_FILE",
		"DOOZER_RWSECRET_PATH":  "DOOZER_RWSECRET_FILE",
		"DOOZER_ROSECRETFILE":   "DOOZER_ROSECRET_FILE",
		"DOOZER_TLS_CA":         "DOOZER_TLSCA",
		"DOOZER_TLSAC":          "DOOZER_TLSCA",
		"DOOZER_TLSCA_FILE":     "DOOZER_TLSCA",
		"DOOZER_TLS_CERT_PATH":  "DOOZER_TLSCERT",
		"DOOZER_TLS_KEY":        "DOOZER_TLSKEY",
		"DOOZER_BOOTURI":        "DOOZER_BOOT_URI",
		"DOOZERD_RWSECRET":      "DOOZER_RWSECRET",
		"DOOZER_USERS":          "DOOZER_USER",
		"DOOZER_USER_PATH":      "DOOZER_USER_FILE",
	} {
		if got := meantVariable(name); got != want {
			t.Errorf("%q: %q, want %q", name, got, want)
		}
	}
	for _, name := range []string{"DOOZER_URI", "DOOZER_RWSECRET", "DOOZER_FILE", "DOOZER_PATH", "DOOZER_REV",
		"DOOZER_HOME", "DOOZER_VERSION", "DOOZER_UI", "DOOZER_USER", "DOOZER_VER",
		"DOOZER_ID", "DOOZER_NAMESPACE", "DOOZER_TEST_PING", "DOOZER_ENV", "PATH", "RWSECRET", "HOME"} {
		if got := meantVariable(name); got != "" {
			t.Errorf("%q: %q", name, got)
		}
	}
}

func TestOfKubernetes(t *testing.T) {
	for _, pair := range []string{
		"DOOZERD_WEB_SERVICE_HOST=10.0.0.1", "DOOZERD_WEB_SERVICE_PORT=8080", "DOOZERD_WEB_SERVICE_PORT_HTTP=8080",
		"DOOZERD_WEB_PORT=tcp://10.0.0.1:8080",
		"DOOZERD_PORT_8046_TCP=tcp://10.0.0.1:8046", "DOOZERD_PORT_8046_TCP_ADDR=10.0.0.1",
		"DOOZERD_PORT_8046_UDP_PROTO=udp", "DOOZER_SERVICE_HOST=fd00::1",
		"DOOZER_URI_PORT=tcp://10.0.0.1:80",
	} {
		if name, value, _ := strings.Cut(pair, "="); !isOfKubernetes(name, value) {
			t.Error(pair)
		}
	}
	for _, pair := range []string{
		"DOOZERD_PORT=8046",
		"DOOZERD_MAX_BYTES=1",
		"DOOZERD_SERVICE=a",
		"DOOZERD_SERVICE_PORT=http",
		"DOOZER_RWSECRET=tcp://x",
	} {
		if name, value, _ := strings.Cut(pair, "="); isOfKubernetes(name, value) {
			t.Error(pair)
		}
	}
}

func TestCleanEnviron(t *testing.T) {
	t.Setenv("DOOZER_RWSECRET", "geheim\r")
	t.Setenv("DOOZER_URI", `"10.0.0.1:8046" `)
	t.Setenv("DOOZERD_MAX_BYTES", "64MB\r\n")
	t.Setenv("DOOZER_HOME", `"x"`)
	t.Setenv("OTHER", "x\r")
	if err := CleanEnviron(); err != nil {
		t.Fatal(err)
	}

	for name, want := range map[string]string{
		"DOOZER_RWSECRET":   "geheim",
		"DOOZER_URI":        "10.0.0.1:8046",
		"DOOZERD_MAX_BYTES": "64MB",
		"DOOZER_HOME":       `"x"`,
		"OTHER":             "x\r",
	} {
		if got := os.Getenv(name); got != want {
			t.Errorf("%s: %q", name, got)
		}
	}
}

func TestCheckSpelling(t *testing.T) {
	t.Setenv("DOOZER_RWSECRET", "geheim")
	t.Setenv("DOOZER_RWSECERT", "geheim")
	t.Setenv("DOOZER_USER_2", "ann:geheim")
	if err := CheckSpelling(); err != nil {
		t.Fatal(err) // the correct one is set, too
	}

	t.Setenv("DOOZER_RWSECRET", "")
	if err := CheckSpelling(); err == nil ||
		err.Error() != `there is no variable "DOOZER_RWSECERT": is it DOOZER_RWSECRET?` {
		t.Error(err)
	}
}
