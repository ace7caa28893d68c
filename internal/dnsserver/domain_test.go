package dnsserver

import (
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	"github.com/miekg/dns"
)

// zoneIn returns a zone with fixed instances, for the values of -dns-zone and -dns-consul. The first domain
// must be doozer.
func zoneIn(t *testing.T, zones, consul string) *zone {
	z := zoneOf(
		`api/a {"host":"10.0.0.1","port":80,"tags":["Primary","v1.2","x=y"]}`,
		`api/b {"host":"10.0.0.2","port":80,"tags":["a"]}`,
		"service/a 10.0.0.3:80", "eu/api 10.0.0.4:80",
	)
	var err error
	z.domains, err = parseDomains(strings.Fields(zones), strings.Fields(consul))
	assert.Equal(t, nil, err)
	return z
}

// checkAddresses asks for the addresses of names. An answer without any is given as its code and the owner
// of its SOA record.
func checkAddresses(t *testing.T, z *zone, answers map[string]string) {
	t.Helper()
	for name, want := range answers {
		m := ask(t, z, maxUDP, nil, name+".", dns.TypeA)
		var got []string
		for _, record := range recordsOf(m.Answer) {
			got = append(got, strings.TrimPrefix(record, name+". A "))
		}
		if got == nil {
			got = append(got, dns.RcodeToString[m.Rcode])
		}
		for _, soa := range m.Ns {
			got = append(got, soa.Header().Name)
		}
		assert.Equal(t, want, strings.Join(got, " "), name)
	}
}

const bothAddresses = "10.0.0.1 10.0.0.2"

func TestSeveralZones(t *testing.T) {
	checkAddresses(t, zoneIn(t, "doozer Svc.Example. eu.doozer", ""), map[string]string{
		"api.doozer":                  bothAddresses,
		"API.svc.example":             bothAddresses,
		"a.api.svc.example":           "10.0.0.1",
		"_api._primary.svc.example":   "10.0.0.1",
		"10-0-0-2-80.api.svc.example": "10.0.0.2",
		"ns.svc.example":              "10.9.9.9",
		"_tcp.svc.example":            "NOERROR svc.example.",
		"none.svc.example":            "NXDOMAIN svc.example.",
		"example":                     "REFUSED",
		"api.service.consul":          "REFUSED",

		// Where domains overlap, the first one that has the name answers.
		"api.eu.doozer":     "10.0.0.4",
		"service.eu.doozer": "10.0.0.3",
		"none.eu.doozer":    "NXDOMAIN eu.doozer.",
	})
}

func TestConsulNames(t *testing.T) {
	const empty, missing = "NOERROR consul.", "NXDOMAIN consul."
	checkAddresses(t, zoneIn(t, "doozer", "dc1.consul Old.consul dc1.consul.example"), map[string]string{
		"api.service.consul":               bothAddresses,
		"api.service.old.consul":           bothAddresses,
		"api.service.dc1.consul.example":   bothAddresses,
		"primary.api.service.dc1.consul":   "10.0.0.1",
		"PRIMARY.Api.Service.Consul":       "10.0.0.1",
		"v1.2.api.service.consul":          "10.0.0.1",
		"x=y.api.service.consul":           "10.0.0.1",
		"a.api.service.consul":             "10.0.0.2", // the tag, not the instance
		"service.service.consul":           "10.0.0.3",
		"_api._tcp.service.consul":         bothAddresses,
		"_api._tcp.consul":                 bothAddresses,
		"_api._primary.service.dc1.consul": "10.0.0.1",
		"_api._primary.dc1.consul":         "10.0.0.1",
		"ns.consul":                        "10.9.9.9",
		"a.api.doozer":                     "10.0.0.1",
		"primary.api.doozer":               "NXDOMAIN doozer.",

		"consul": empty, "dc1.consul": empty, "service.consul": empty, "service.dc1.consul": empty,
		"_tcp.service.consul": empty, "_primary.dc1.consul": empty, "2.api.service.consul": empty,

		"api.service.dc2.consul": missing, "api.consul": missing, "api.dc1.consul": missing,
		"b.api.service.consul": missing, "tcp.api.service.consul": missing, "_api._udp.service.consul": missing,
		"_api._.service.consul": missing, "api._tcp.service.consul": missing, "_api._a._tcp.service.consul": missing,
		"none.service.consul": missing, "n1.node.consul": missing, `a\.api.service.consul`: missing,
	})
}

// The names of "dns-zone = service.consul" keep their answers next to Consul's forms.
func TestZoneComesBeforeConsulNames(t *testing.T) {
	checkAddresses(t, zoneIn(t, "doozer service.consul", "dc1.consul"), map[string]string{
		"a.api.service.consul":       "10.0.0.1",
		"a.api.service.dc1.consul":   "10.0.0.2",
		"primary.api.service.consul": "10.0.0.1",
		"none.service.consul":        "NXDOMAIN service.consul.",
	})
}

// A resolver may forward only the domain of the question, so the targets must lie in it.
func TestTargetsStayInTheDomain(t *testing.T) {
	z := zoneIn(t, "doozer svc.example", "dc1.consul")
	for name, parent := range map[string]string{
		"_api._primary.doozer.":           "doozer.",
		"_api._primary.svc.example.":      "svc.example.",
		"_api._primary.consul.":           "service.consul.",
		"primary.api.service.dc1.consul.": "service.dc1.consul.",
	} {
		target := "10-0-0-1-80.api." + parent
		m := ask(t, z, maxUDP, nil, name, dns.TypeSRV)
		assert.Equal(t, []string{name + " SRV 0 1 80 " + target}, recordsOf(m.Answer))
		assert.Equal(t, []string{target + " A 10.0.0.1"}, recordsOf(m.Extra))
		assert.Equal(t, recordsOf(m.Extra), recordsOf(ask(t, z, maxUDP, nil, target, dns.TypeA).Answer))
	}
	m := ask(t, z, maxUDP, nil, "consul.", dns.TypeNS)
	assert.Equal(t, []string{"consul. NS ns.consul."}, recordsOf(m.Answer))
	assert.Equal(t, []string{"ns.consul. A 10.9.9.9"}, recordsOf(m.Extra))
}

func TestAllDomainsFollowTheZone(t *testing.T) {
	z := zoneIn(t, "doozer svc.example", "dc1.consul")
	checkAddresses(t, z, map[string]string{"api.svc.example": bothAddresses, "api.service.consul": bothAddresses})
	z.replaceService(8, zoneOf("api/c 10.0.0.9:80").service("api"))
	checkAddresses(t, z, map[string]string{"api.svc.example": "10.0.0.9", "api.service.consul": "10.0.0.9"})

	z.isIncomplete, z.heldUntil = true, time.Now().Add(time.Hour)
	checkAddresses(t, z, map[string]string{"api.svc.example": "SERVFAIL", "api.service.consul": "SERVFAIL"})
}

func TestWrongConsulDomains(t *testing.T) {
	for _, value := range []string{"", "consul", "service.consul", "dc 1.consul", ".consul"} {
		_, err := parseDomains([]string{"doozer"}, []string{value})
		assert.T(t, err != nil && strings.Contains(err.Error(), "as in dc1.consul"), value, err)
	}
}
