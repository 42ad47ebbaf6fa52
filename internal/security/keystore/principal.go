package keystore

import (
	"crypto/x509"
	"encoding/asn1"
	"encoding/hex"
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// PrincipalMapper maps a certificate to a user with ssl.principal.mapping.rules. The first matching rule applies.
type PrincipalMapper []rule

// rule rewrites a distinguished name that it matches in full. Without a pattern it is DEFAULT, which keeps the
// name.
type rule struct {
	pattern     *regexp.Regexp
	replacement string
	changeCase  func(string) string
}

// ParsePrincipalRules reads Kafka's rules: RULE:^CN=(.*?),OU=Castle.*$/$1/L,DEFAULT.
func ParsePrincipalRules(text string) (names PrincipalMapper, err error) {
	rest := strings.TrimSpace(text)
	if rest == "" {
		return PrincipalMapper{{}}, nil
	}
	for rest != "" {
		var r rule
		if after, ok := strings.CutPrefix(rest, "DEFAULT"); ok {
			rest = after
		} else if r, rest, err = parseRule(rest); err != nil {
			return nil, fmt.Errorf("ssl.principal.mapping.rules: %w", err)
		}
		names = append(names, r)
		if rest = strings.TrimLeft(rest, " \t"); rest == "" {
			break
		}
		if rest[0] != ',' && rest[0] != '\n' {
			return nil, fmt.Errorf("ssl.principal.mapping.rules: unexpected %q after a rule: want a comma", rest)
		}
		rest = strings.TrimSpace(rest[1:])
	}
	return names, nil
}

// parseRule parses RULE:PATTERN/REPLACEMENT/, optionally followed by L or U for lower or upper case.
func parseRule(text string) (r rule, rest string, err error) {
	rest, ok := strings.CutPrefix(text, "RULE:")
	if !ok {
		return r, "", fmt.Errorf("%q: want DEFAULT or RULE:PATTERN/REPLACEMENT/", text)
	}
	pattern, rest, ok1 := cutSlash(rest)
	by, rest, ok2 := cutSlash(rest)
	if !ok1 || !ok2 {
		return r, "", fmt.Errorf("%q: want RULE:PATTERN/REPLACEMENT/", text)
	}
	if r.pattern, err = regexp.Compile("^(?:" + pattern + ")$"); err != nil {
		return r, "", err
	}
	r.replacement = replacement(by, r.pattern.NumSubexp())
	switch {
	case strings.HasPrefix(rest, "L"):
		r.changeCase, rest = strings.ToLower, rest[1:]
	case strings.HasPrefix(rest, "U"):
		r.changeCase, rest = strings.ToUpper, rest[1:]
	}
	return r, rest, nil
}

// replacement translates a Java replacement string to Go syntax. As in Kafka, a backslash escapes the next
// character, a group reference uses the longest run of digits that names an existing group, and a reference to a
// nonexistent group stays literal.
func replacement(java string, groups int) string {
	return regexp.MustCompile(`\\(?s:.)|\$\d+`).ReplaceAllStringFunc(java, func(s string) string {
		if s[0] == '\\' {
			return strings.ReplaceAll(s[1:], "$", "$$")
		}
		group, end := 0, 1
		for ; end < len(s) && group*10+int(s[end]-'0') <= groups; end++ {
			group = group*10 + int(s[end]-'0')
		}
		if end == 1 {
			return "$" + s
		}
		return fmt.Sprintf("${%d}%s", group, s[end:])
	})
}

// cutSlash cuts a text at the first slash that has no backslash before it.
func cutSlash(text string) (before, after string, found bool) {
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case '/':
			return text[:i], text[i+1:], true
		}
	}
	return "", "", false
}

var errNoRuleMatches = errors.New("keystore: no rule in ssl.principal.mapping.rules matches")

// Principal returns the user name for a certificate.
func (n PrincipalMapper) Principal(c *x509.Certificate) (string, error) {
	name := subject(c)
	for _, r := range n {
		if r.pattern == nil {
			return name, nil
		}
		if !r.pattern.MatchString(name) {
			continue
		}
		if name = r.pattern.ReplaceAllString(name, r.replacement); r.changeCase != nil {
			name = r.changeCase(name)
		}
		return name, nil
	}
	return "", fmt.Errorf("%w %q", errNoRuleMatches, name)
}

// attributeSET is an encoded relative distinguished name. Package asn1 treats a type whose name ends in SET as a
// set.
type attributeSET []struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

// words returns the attributes that Java prints by keyword. Others are printed as OIDs.
func words() map[string]string {
	return map[string]string{
		"2.5.4.3": "CN", "2.5.4.6": "C", "2.5.4.7": "L", "2.5.4.8": "ST", "2.5.4.9": "STREET", "2.5.4.10": "O", "2.5.4.11": "OU",
		"0.9.2342.19200300.100.1.25": "DC", "0.9.2342.19200300.100.1.1": "UID",
	}
}

// subject formats a certificate's distinguished name as Java does, last component first, which is the form that
// Kafka's rules match.
func subject(c *x509.Certificate) string {
	var parts []attributeSET
	if _, err := asn1.Unmarshal(c.RawSubject, &parts); err != nil {
		return c.Subject.String()
	}
	known := words()
	var out []string
	for i := len(parts) - 1; i >= 0; i-- {
		var one []string
		for _, a := range parts[i] {
			var text string
			word := known[a.Type.String()]
			if _, err := asn1.Unmarshal(a.Value.FullBytes, &text); word == "" || err != nil {
				one = append(one, a.Type.String()+"=#"+hex.EncodeToString(a.Value.FullBytes))
				continue
			}
			one = append(one, word+"="+escaped(text))
		}
		out = append(out, strings.Join(one, "+"))
	}
	return strings.Join(out, ",")
}

// escaped escapes an attribute value as Java does.
func escaped(text string) string {
	var b strings.Builder
	for i, r := range text {
		if strings.ContainsRune(`,+"\<>;=#`, r) || i == 0 && r == ' ' || r == ' ' && i == len(text)-1 {
			b.WriteByte('\\')
		}
		b.WriteRune(r)
	}
	return b.String()
}
