package settings

import "slices"

// Scope says where a setting of doozerd can be stored.
type Scope int

// The scopes.
const (
	Shared      Scope = iota // allowed in the cluster file, and in one machine's settings
	OftenLocal               // like Shared, but machines often have different values
	PerMachine               // allowed only in one machine's settings
	OneRun                   // concerns one run of the program, so not allowed in the cluster file
	CommandLine              // never stored, because it would take effect at every start
)

// Trait is a property of a setting. Traits combine with |.
type Trait int

// The traits.
const (
	IsPath       Trait = 1 << iota // the value names a local file or directory
	IsList                         // several values add up
	Listens                        // the node listens at this address
	FindsNode                      // command-line tools need the setting to reach the running node
	TiesMachine                    // a machine that has this setting is taken to belong to a cluster
	Required                       // names the cluster, so every cluster file has it, and an empty variable is an error
	EmptyIsUnset                   // a line without a value, as a template leaves it, is ignored
	Protects                       // guards data or access, so even an empty variable is an error
	EmptyIsValue                   // the empty value has a meaning
	Reloads                        // SIGHUP applies a change, in doozerd's reloadSettings
	OnlyAtStart                    // the setting no longer matters once the node serves
	OpensAccess                    // true turns authentication off
	GuardsAccess                   // false turns authentication off
)

// Row describes a setting of doozerd. The type, the default and the help are in the flag's definition.
type Row struct {
	Name   string
	Alias  string // an earlier name; "": none
	Scope  Scope
	Traits Trait
}

// Has reports whether the setting has one of some traits.
func (r Row) Has(t Trait) bool { return r.Traits&t != 0 }

// Topic is a group of settings that the help explains together.
type Topic struct {
	Title string
	Rows  []Row
}

// NodeTopics returns the table of all settings of doozerd, in the order of its help.
func NodeTopics() []Topic {
	return []Topic{
		{"the cluster", []Row{
			{Name: "peers", Alias: "a", Traits: Required | FindsNode | TiesMachine | OnlyAtStart | IsList},
			{Name: "members", Traits: Required | FindsNode | TiesMachine | OnlyAtStart},
			{Name: "listen", Alias: "l", Scope: PerMachine, Traits: Listens | FindsNode | TiesMachine},
			{Name: "advertise", Scope: PerMachine, Traits: FindsNode | TiesMachine | EmptyIsValue},
			{Name: "allow-alone", Scope: PerMachine},
			{Name: "http", Alias: "w", Scope: PerMachine, Traits: Listens | EmptyIsValue},
			{Name: "hosts", Scope: OftenLocal, Traits: IsList},
			{Name: "cluster-name", Alias: "c", Traits: Required | FindsNode | TiesMachine | EmptyIsUnset},
			{Name: "b", Traits: TiesMachine | EmptyIsValue},
			{Name: "data-dir", Alias: "recover", Scope: PerMachine, Traits: IsPath | FindsNode | Protects},
			{Name: "volume", Scope: PerMachine, Traits: IsPath},
			{Name: "journal-socket", Scope: OftenLocal, Traits: IsPath},
			{Name: "bootstrap-once", Traits: OnlyAtStart | Protects},
			{Name: "fast-writes", Traits: OnlyAtStart},
			{Name: "prefer"},
			{Name: "secrets", Scope: PerMachine, Traits: IsPath | FindsNode | TiesMachine | Protects},
			{Name: "open-reads", Scope: OftenLocal, Traits: OpensAccess},
			{Name: "open-writes", Traits: OpensAccess},
		}},
		{"disaster recovery", []Row{
			{Name: "force-quorum", Scope: CommandLine},
			{Name: "supersede", Scope: CommandLine},
			{Name: "reverse", Scope: CommandLine},
			{Name: "backup", Scope: CommandLine, Traits: IsPath},
			{Name: "drill", Scope: PerMachine, Traits: FindsNode},
			{Name: "follow", Scope: CommandLine},
			{Name: "raise-revisions", Scope: CommandLine},
			{Name: "yes", Scope: CommandLine},
			{Name: "may-bootstrap", Scope: CommandLine},
			{Name: "may-bootstrap-until", Scope: PerMachine, Traits: OnlyAtStart},
			{Name: "idle", Scope: CommandLine},
			{Name: "set-aside", Scope: CommandLine},
			{Name: "restore-journal", Scope: OneRun, Traits: IsPath},
			{Name: "restore-alone", Scope: OneRun},
			{Name: "restore-above", Scope: OneRun},
			{Name: "salvage", Scope: OneRun},
			{Name: "restore", Scope: OneRun, Traits: IsPath},
		}},
		{"DNS", []Row{
			{Name: "dns", Traits: Listens | EmptyIsUnset},
			{Name: "dns-zone", Traits: EmptyIsUnset | IsList},
			{Name: "dns-consul", Traits: EmptyIsUnset | IsList},
			{Name: "dns-dir", Traits: EmptyIsUnset},
			{Name: "dns-user", Traits: Protects},
			{Name: "dns-open"},
		}},
		{"etcd's clients", []Row{
			{Name: "etcd", Traits: Listens},
			{Name: "etcdca", Traits: IsPath},
			{Name: "etcdcerts"},
			{Name: "etcdflags", Scope: OftenLocal},
		}},
		{"limits", []Row{
			{Name: "max-bytes"},
			{Name: "max-clients"},
			{Name: "max-clients-host"},
			{Name: "max-watches"},
			{Name: "hist"},
			{Name: "histbytes"},
		}},
		{"failover and shutdown", []Row{
			{Name: "timeout"},
			{Name: "fill"},
			{Name: "pulse"},
			{Name: "drain"},
		}},
		{"TLS", []Row{
			{Name: "tlscert", Scope: PerMachine, Traits: IsPath | FindsNode | Protects},
			{Name: "tlskey", Scope: PerMachine, Traits: IsPath | FindsNode | Protects},
			{Name: "tlsca", Scope: PerMachine, Traits: IsPath | FindsNode | Protects | TiesMachine},
			{Name: "tlscakey", Scope: PerMachine, Traits: IsPath | FindsNode | Protects},
			{Name: "tlslifetime"},
			{Name: "tlsclients", Traits: GuardsAccess | Protects},
		}},
		{"settings and logging", []Row{
			{Name: "config", Scope: OneRun, Traits: IsPath | FindsNode | Protects},
			{Name: "check", Scope: OneRun},
			{Name: "check-secrets", Scope: OneRun, Traits: IsPath},
			{Name: "loglevel", Scope: OftenLocal, Traits: Reloads},
			{Name: "logformat"},
			{Name: "pprof", Scope: OftenLocal},
			{Name: "alive", Scope: OneRun},
			{Name: "v", Scope: OneRun},
			{Name: "version", Scope: OneRun},
		}},
	}
}

func nodeRows() (rows []Row) {
	for _, t := range NodeTopics() {
		rows = append(rows, t.Rows...)
	}
	return rows
}

// NodeRow returns the setting of doozerd with a name or an alias, or else the zero Row.
func NodeRow(name string) Row {
	rows := nodeRows()
	i := slices.IndexFunc(rows, func(r Row) bool { return r.Name == name || r.Alias == name })
	if i < 0 || name == "" {
		return Row{}
	}
	return rows[i]
}

// NodeNames returns the names of the settings of doozerd that have one of some traits.
func NodeNames(t Trait) (names []string) {
	for _, r := range nodeRows() {
		if r.Has(t) {
			names = append(names, r.Name)
		}
	}
	return names
}
