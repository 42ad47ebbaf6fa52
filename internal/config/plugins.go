package config

import (
	"regexp"
	"slices"
	"strings"
)

// builtInClasses lists the settings that name a Java class or provider for authentication or policy. For each it gives the
// values whose behavior is built into Barnabas.
func builtInClasses() map[string][]string {
	const security, oauth = "org.apache.kafka.common.security.", "org.apache.kafka.common.security.oauthbearer."
	return map[string][]string{
		"principal.builder.class": {security + "authenticator.DefaultKafkaPrincipalBuilder"},
		"sasl.server.callback.handler.class": {
			security + "authenticator.SaslServerCallbackHandler", security + "plain.internals.PlainServerCallbackHandler",
			security + "scram.internals.ScramServerCallbackHandler", oauth + "OAuthBearerValidatorCallbackHandler",
			oauth + "secured.OAuthBearerValidatorCallbackHandler", oauth + "internals.unsecured.OAuthBearerUnsecuredValidatorCallbackHandler",
		},
		"sasl.client.callback.handler.class": {security + "authenticator.SaslClientCallbackHandler", oauth + "internals.OAuthBearerSaslClientCallbackHandler"},
		"sasl.login.callback.handler.class": {
			security + "authenticator.AbstractLogin$DefaultLoginCallbackHandler", oauth + "OAuthBearerLoginCallbackHandler",
			oauth + "secured.OAuthBearerLoginCallbackHandler", oauth + "internals.unsecured.OAuthBearerUnsecuredLoginCallbackHandler",
		},
		"sasl.login.class":                     {security + "authenticator.DefaultLogin", oauth + "internals.OAuthBearerRefreshingLogin"},
		"sasl.oauthbearer.jwt.validator.class": {oauth + "DefaultJwtValidator", oauth + "BrokerJwtValidator"},
		"sasl.oauthbearer.jwt.retriever.class": {oauth + "DefaultJwtRetriever", oauth + "ClientCredentialsJwtRetriever", oauth + "FileJwtRetriever"},
		"ssl.engine.factory.class":             {security + "ssl.DefaultSslEngineFactory"},
		"security.providers":                   nil,
		"ssl.provider":                         {"SunJSSE"},
		"ssl.trustmanager.algorithm":           {"PKIX", "SunPKIX", "X509", "X.509", "SunX509"},
		"create.topic.policy.class.name":       nil,
		"alter.config.policy.class.name":       nil,
	}
}

// pluginIn returns the authentication or policy plugin that a setting names, or "" if Barnabas has that behavior built in.
// Ignoring a plugin would let in a client, or allow a change, that the plugin rejects.
func pluginIn(name, value string) string {
	value = strings.TrimSpace(value)
	if name != "sasl.jaas.config" && isSetting(name, "sasl.jaas.config") {
		m := loginModuleClass.FindStringSubmatch(value)
		if m != nil && !isBuiltInClass(m[1]) && !strings.HasSuffix(m[1], ".Krb5LoginModule") { // Kerberos is rejected where it is enabled.
			return m[1]
		}
	}
	for key, classes := range builtInClasses() {
		if isSetting(name, key) && !slices.ContainsFunc(classes, func(class string) bool { return strings.EqualFold(class, value) }) {
			return value
		}
	}
	return ""
}

var loginModuleClass = regexp.MustCompile(`(?i)^(\w+(?:\.[\w$]+)+)\s+(?:required|requisite|sufficient|optional)\b`)
