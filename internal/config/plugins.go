package config

import (
	"maps"
	"slices"
	"strings"
)

// builtInClasses lists the settings that name a Java class for authentication or policy. For each it gives the
// Kafka classes whose behavior is built into Barnabas.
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
		"create.topic.policy.class.name":       nil,
		"alter.config.policy.class.name":       nil,
	}
}

// AccessPlugins returns, as name=class, the settings that name an authentication or policy plugin which Barnabas
// cannot run. Ignoring one would let in a client, or allow a change, that the plugin rejects.
func AccessPlugins(settings map[string]string) (plugins []string) {
	builtIn := builtInClasses()
	for _, name := range sortedKeys(settings) {
		class := strings.TrimSpace(settings[name])
		for key, classes := range builtIn {
			applies := name == key || strings.HasPrefix(name, listenerPrefix) && strings.HasSuffix(name, "."+key)
			if applies && class != "" && !slices.Contains(classes, class) {
				plugins = append(plugins, name+"="+class)
			}
		}
	}
	return plugins
}

// AccessPlugins applies the function [AccessPlugins] to the static and dynamic settings in effect.
func (b *Broker) AccessPlugins() []string {
	settings := maps.Clone(b.static)
	maps.Copy(settings, b.clusterDefaults)
	maps.Copy(settings, b.dynamic)
	return AccessPlugins(settings)
}
