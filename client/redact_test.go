package client

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/rights/access"
)

const printedSecret = "NEVERSHOWTHISSECRET234567AB"

// assertHidesSecret prints and logs values, and for pointers also their targets.
func assertHidesSecret(t *testing.T, values ...any) {
	t.Helper()
	for _, value := range values {
		var out strings.Builder
		for _, verb := range []string{"%v", "%+v", "%#v", "%s", "%q"} {
			fmt.Fprintf(&out, verb+verb, value, reflect.Indirect(reflect.ValueOf(value)))
		}
		slog.New(slog.NewTextHandler(&out, nil)).Info("", "value", value)
		slog.New(slog.NewJSONHandler(&out, nil)).Info("", "value", value)
		if _, isURI := value.(*URI); !isURI {
			_ = json.NewEncoder(&out).Encode(value) // A refusal shows nothing.
		}
		if strings.Contains(out.String(), printedSecret) {
			t.Errorf("%T shows the secret", value)
		}
	}
}

func TestSettingsHideSecrets(t *testing.T) {
	t.Parallel()
	path, address := filepath.Join(t.TempDir(), "client"), "doozer:?ca=a:1&sk="+printedSecret
	assert.Equal(t, nil, os.WriteFile(path, []byte("nodes = a:1\ntls = false\nsecret = "+printedSecret+"\n"), 0o600))
	cfg, _, err := Config{Boot: address}.WithFile(path)
	assert.Equal(t, nil, err)
	type service struct{ doozer Config } // fmt calls no methods of an unexported field
	fromFile, _, err := Config{}.WithFile(path)
	assert.Equal(t, nil, err)
	fromEnv := Config{}.WithEnv(func(key string) string {
		return map[string]string{"DOOZER_RWSECRET": printedSecret, "DOOZER_BOOT_URI": address}[key]
	})
	assertHidesSecret(t, service{fromFile}, service{fromEnv}, service{fromFile.WithEnv(os.Getenv)})
	assert.Equal(t, printedSecret+address, fromFile.Revealed().Secret+fromEnv.Revealed().Boot)
	cfg.OldSecret = printedSecret
	u, err := ParseURI(address)
	assert.Equal(t, nil, err)
	_, invalid := ParseURI(address + "%")
	assertHidesSecret(t, &cfg, []Config{cfg}, cfg.ClientFile, cfg.ClientFile.First, u, invalid)

	want := `client.URI{Addrs:[]string{"a:1"}, Cluster:"", Secret:"…",`
	assert.T(t, strings.HasPrefix(fmt.Sprintf("%#v", u), want), "the other fields are not printed:", u)
	stored, err := json.Marshal(u)
	assert.T(t, strings.Contains(string(stored), printedSecret), "a stored URI has lost its secret:", err)
}

func TestObjectsHideSecrets(t *testing.T) {
	t.Parallel()
	secrets, err := access.New(printedSecret, "")
	assert.Equal(t, nil, err)
	nodeConfig := steadyConfig()
	nodeConfig.Secrets = secrets
	ctx, cfg := t.Context(), Config{Secret: printedSecret}
	uri := "doozer:?ca=" + startNode(t, nodeConfig).Addr + "&sk=" + printedSecret
	var objects []any
	keep := func(object any, err error) {
		t.Helper()
		assert.Equal(t, nil, err)
		objects = append(objects, object)
	}

	c := dialClient(t, cfg, uri)
	session, err := c.NewSession(ctx)
	keep(session, err)
	keep(session.Lock(ctx, "/lock"))
	keep(c.Election("/leader").Campaign(ctx, session, nil))
	keep(c.Watch(ctx, "/a", 0))
	registration, err := c.Register(ctx, "/s", "a", []byte("b:1"))
	keep(registration, err)
	mirror, err := cfg.SavedMirror(ctx, uri, "/a", SavedCopy{File: filepath.Join(t.TempDir(), "copy")})
	keep(mirror, err)
	_, denied := Dial(ctx, uri+"-wrong")
	assert.NotEqual(t, nil, denied)

	// fmt reads fields without their locks, so the goroutines have to end first.
	mirror.Close()
	assert.Equal(t, nil, registration.Close(ctx))
	assert.Equal(t, nil, session.Close(ctx))
	c.Close()
	assertHidesSecret(t, append(objects, c, c.Barrier("/b"), c.Election("/e"), denied)...)
}

type appSettings struct{ Config }

func (appSettings) String() string { return "the app's own text" }

func TestEmbeddingStructKeepsItsString(t *testing.T) {
	assert.Equal(t, "the app's own text", fmt.Sprint(appSettings{}))
}
