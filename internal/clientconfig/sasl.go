package clientconfig

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"

	"golang.org/x/term"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/lib/inputfile"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/sasl"
)

// ErrNoPassword is returned when a required password is missing.
var ErrNoPassword = errors.New("no password: set BARNABAS_PASSWORD, or add it to the clusters file")

const wantMechanism = "want PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER"

// CheckMechanism returns an error if the SASL mechanism is not supported.
func (s *Settings) CheckMechanism() error {
	switch strings.ToUpper(s.SASL) {
	case "", "PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER":
		return nil
	case "GSSAPI":
		return misuse.Errorf("Kerberos (GSSAPI, Kafka's default) is not supported yet: %s", wantMechanism)
	}
	return misuse.Errorf("SASL mechanism %s: %s", quoteWord(s.SASL), wantMechanism)
}

func (s *Settings) mechanism(prompt func(user string) (string, error)) (sasl.Mechanism, error) {
	name := strings.ToUpper(s.SASL)
	if name == "" && s.Token != "" {
		name = "OAUTHBEARER"
	}
	if err := s.CheckMechanism(); err != nil { // This comes before the prompt for a password.
		return nil, err
	}
	if name == "OAUTHBEARER" {
		if s.MSK != nil && s.Token == "" && s.getenv("BARNABAS_TOKEN") == "" {
			return s.mskMechanism()
		}
		return s.oauthMechanism()
	}
	if s.User == "" {
		if err := s.useJAASFile(); err != nil {
			return nil, err
		}
	}
	if s.User == "" {
		return nil, misuse.Errorf("SASL needs a user: set --user (--sasl-user in quota commands), sasl.jaas.config or sasl.username, " +
			"or name a JAAS file with a KafkaClient section in KAFKA_OPTS")
	}
	password, err := s.password(prompt)
	switch {
	case err != nil:
		return nil, err
	case name == "PLAIN":
		return sasl.Plain(s.User, password), nil
	case !s.Delegated && name == "SCRAM-SHA-256":
		return sasl.ScramSHA256(s.User, password), nil
	case !s.Delegated:
		return sasl.ScramSHA512(s.User, password), nil
	}
	secret, err := base64.StdEncoding.DecodeString(password)
	if err != nil {
		return nil, errors.New("tokenauth: the password of a delegation token is its HMAC in base64, as kafka-delegation-tokens shows it")
	}
	if name == "SCRAM-SHA-256" {
		return sasl.TokenSHA256(s.User, secret), nil
	}
	return sasl.TokenSHA512(s.User, secret), nil
}

func (s *Settings) password(prompt func(user string) (string, error)) (string, error) {
	switch {
	case s.Password != "":
		return s.Password, nil
	case s.PasswordVariable != "":
		return passwordFromVariable(s.PasswordVariable)
	case s.PasswordFile != "":
		return passwordFromFile(s.PasswordFile)
	case s.getenv("BARNABAS_PASSWORD") != "":
		return s.getenv("BARNABAS_PASSWORD"), nil
	case prompt == nil:
		return "", ErrNoPassword
	}
	return prompt(s.User)
}

// usualVariable matches the names that errors may show. Any other text may be the password itself, put there by mistake.
var usualVariable = regexp.MustCompile(`^[A-Z][A-Z0-9]*(_[A-Z0-9]+)+$`)

// passwordFromVariable has no fallback, because BARNABAS_PASSWORD may be meant for another cluster.
func passwordFromVariable(name string) (string, error) {
	if password := os.Getenv(name); password != "" {
		return password, nil
	}
	return "", fmt.Errorf("password-env: %s is not set, or is empty", describeVariable(name))
}

func describeVariable(name string) string {
	if !usualVariable.MatchString(name) {
		name = "(name not shown)"
	}
	return "the environment variable " + name
}

// SecretSource says where an entry of the clusters file has its password or token, or is "" if it has none.
func (s *Settings) SecretSource() string {
	switch {
	case s.Password != "" || s.Token != "":
		return "the clusters file"
	case s.PasswordVariable != "":
		return describeVariable(s.PasswordVariable)
	case s.PasswordFile != "":
		return "the file " + s.PasswordFile
	}
	return ""
}

func passwordFromFile(path string) (string, error) {
	password, err := inputfile.ReadPassword(path)
	switch {
	case err != nil:
		return "", fmt.Errorf("password-file: %w", err)
	case password == "":
		return "", fmt.Errorf("password-file: the first line of %s is empty", path)
	}
	return password, nil
}

// checkPasswordSource rejects an entry of the clusters file in which password-env or password-file would have no effect.
func (s *Settings) checkPasswordSource() error {
	switch {
	case s.PasswordVariable == "" && s.PasswordFile == "":
		return nil
	case s.Password != "" || s.PasswordVariable != "" && s.PasswordFile != "":
		return errors.New("password, password-env and password-file exclude each other")
	case s.User == "":
		return errors.New("password-env and password-file need a user")
	case strings.EqualFold(s.SASL, "OAUTHBEARER") || s.SASL == "" && s.Token != "":
		return errors.New("password-env and password-file do not apply to OAUTHBEARER")
	}
	return nil
}

// useJAASFile takes the credentials from the KafkaClient section of the JAAS file that KAFKA_OPTS names, if there is one.
func (s *Settings) useJAASFile() error {
	if s.IgnoreEnvironment {
		return nil
	}
	sections, err := config.ReadJAASFile(os.Environ())
	for _, entry := range sections["KafkaClient"] {
		s.useJAAS(entry)
	}
	return err
}

// useJAAS fills in the credentials that are still missing from the options of a login module.
func (s *Settings) useJAAS(entry string) {
	options := config.JAASOptions(entry)
	if s.User == "" && options["username"] != "" {
		s.User, s.Password, s.Delegated = options["username"], options["password"], strings.EqualFold(options["tokenauth"], "true")
	}
	s.Token = cmp.Or(s.Token, options["oauth.access.token"])
	s.OAuth.useJAAS(options)
}

// AskPassword prompts for a password on the terminal, without echo.
func AskPassword(user string) (string, error) {
	in := int(os.Stdin.Fd())
	if !term.IsTerminal(in) {
		return "", ErrNoPassword
	}
	fmt.Fprintf(os.Stderr, "Password of %s: ", user)
	password, err := term.ReadPassword(in)
	fmt.Fprintln(os.Stderr)
	return string(password), err
}
