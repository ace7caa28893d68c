package rights

import "github.com/ha/doozer/proto"

// Level returns how much the user may do.
func (u *User) Level() proto.Rights {
	switch {
	case u.IsAdmin():
		return proto.RightsAdmin
	case u == reader:
		return proto.RightsReader
	}
	return proto.RightsRules
}

// Describe returns all that a client may learn about its own user: everything but the secrets.
func (u *User) Describe() *proto.UserRules {
	d := &proto.UserRules{Rights: u.Level(), Rules: []string{}}
	if u == nil {
		return d
	}
	d.User, d.Monitor, d.AddsUp, d.Rules = u.Name, u.Monitor, u.AddsUp, u.RuleTexts()
	for _, group := range u.joined {
		d.Groups = append(d.Groups, proto.GroupRules{
			Group: group.Name, Until: u.Until[group.Name], Monitor: group.Monitor, Rules: group.RuleTexts(),
		})
	}
	return d
}

// RuleTexts returns the rules in the file of the user or group. The result is not nil.
func (u *User) RuleTexts() []string {
	texts := make([]string, len(u.Rules))
	for i, r := range u.Rules {
		texts[i] = r.String()
	}
	return texts
}
