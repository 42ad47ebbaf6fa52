package config

// httpRows declares the broker settings for the HTTP API and the console.
func httpRows() []row {
	return []row{
		{
			"http.api.consumer.idle.timeout.ms", Int, "300000", atLeast(1), readOnly | ours, works,
			"Time without a request after which a REST consumer instance is deleted.",
		},
		{
			"http.api.dialect", String, "auto", oneOf("auto", "barnabas", "confluent"), readOnly | ours, works,
			"With confluent, the REST proxy converts JSON as Confluent's does. auto is confluent in new clusters, and barnabas " +
				"in upgraded or migrated ones. A change can move JSON keys to other partitions.",
		},
		{
			"http.api.enable", String, "auto", oneOf("auto", "true", "false"), readOnly | ours, works,
			"Serves the REST proxy, the schema registry and the console on http.listen. With auto, only if that is a loopback address.",
		},
		{
			"http.api.hosts", List, "", nil, readOnly | ours, works,
			"Host names that requests may use besides IP addresses, localhost and the node's own names; * is any. This prevents DNS rebinding. " +
				"It applies to all routes if http.listen is a loopback address, and otherwise to unauthenticated requests to the HTTP API.",
		},
		{
			"http.api.max.body.bytes", Int, "33554432", atLeast(1024), readOnly | ours, works,
			"Maximum size of a request body of the HTTP API.",
		},
		{
			"http.api.max.consumers", Int, "256", atLeast(1), readOnly | ours, works,
			"Maximum number of REST consumer instances, event streams and partition reads on a node. Each buffers up to 4 MiB.",
		},
		{
			"http.console.connect.keystore.location", String, "", nil, readOnly | ours, works,
			"A PEM file with the certificate and the key that the console presents to the Connect workers.",
		},
		{
			"http.console.connect.login", Password, null, httpLogin, readOnly | ours, works,
			"NAME:PASSWORD for the Connect workers' basic authentication.",
		},
		{
			"http.console.connect.truststore.location", String, "", nil, readOnly | ours, works,
			"A PEM file with the CAs of the Connect workers' certificates. The default is the system's CAs.",
		},
		{
			"http.console.connect.url", String, "", nil, readOnly | ours, works,
			"The URL of a Kafka Connect worker's REST API, or several of one Connect cluster, separated by commas. " +
				"It lets users with ALTER on the cluster manage connectors in the console.",
		},
		{
			"http.console.oidc.allowed.groups", List, "", nil, readOnly | ours, works,
			"The issuer's groups whose members may log in to the console, besides http.console.oidc.allowed.users. Write a comma in a name as %2C.",
		},
		{
			"http.console.oidc.allowed.users", List, "", nil, readOnly | ours, works,
			"The people who may log in to the console, by the value of their user claim; * is everyone. If this and " +
				"http.console.oidc.allowed.groups are empty, everyone may log in, and the node needs an authorizer.",
		},
		{
			"http.console.oidc.client.id", String, "", nil, readOnly | ours, works,
			"The console's client id at the OpenID Connect issuer.",
		},
		{
			"http.console.oidc.client.secret", Password, null, nil, readOnly | ours, works,
			"The console's client secret. A public client has none.",
		},
		{
			GroupUsersKey, List, "", nil, readOnly | ours, works,
			"Pairs GROUP=USER. A member of one of these groups of the issuer acts in the console as the principal User:USER of the first pair that matches.",
		},
		{
			"http.console.oidc.groups.claim", String, "groups", nil, readOnly | ours, works,
			"The claim that lists a user's groups or roles.",
		},
		{
			"http.console.oidc.issuer.url", String, "", nil, readOnly | ours, works,
			"Lets users log in to the console through this OpenID Connect issuer.",
		},
		{
			"http.console.oidc.scopes", List, "profile,email", nil, readOnly | ours, works,
			"The scopes that the console requests besides openid.",
		},
		{
			"http.console.oidc.user.claim", String, "sub", nil, readOnly | ours, works,
			"The claim of the ID token that becomes the Kafka principal. Users must not be able to choose its value.",
		},
		{
			"http.console.read.only", Boolean, "false", nil, readOnly | ours, works,
			"Makes this node's console reject all changes. It does not restrict the REST proxy, the schema registry or Kafka clients.",
		},
		{
			"http.external.url", String, "", nil, readOnly | ours, works,
			"The URL under which a reverse proxy serves http.listen, with any path prefix, such as https://ops.example.com/kafka.",
		},
		{
			"http.listen", String, "127.0.0.1:9644", addressOrOff, readOnly | ours, works,
			"Address of the HTTP listener, which serves metrics, health probes and the HTTP API; empty turns it off.",
		},
		{
			"http.login", Password, null, httpLogin, readOnly | ours, works,
			"NAME:PASSWORD for basic authentication on the HTTP endpoints except /live and /ready. " +
				"If Kafka clients must authenticate, the HTTP API and the console take their credentials instead.",
		},
		{
			PlaintextPasswordsKey, Boolean, "false", nil, readOnly | ours, works,
			"Lets the HTTP API accept passwords and tokens from other machines without TLS, although the Kafka listeners do not. " +
				"Use it if a service mesh encrypts the traffic, or while clients move to HTTPS.",
		},
		{
			"http.pprof", Boolean, "false", nil, readOnly | ours, works,
			"Serves Go's profiles under /debug/pprof/ at http.listen.",
		},
		{
			"http.tls", Boolean, "false", nil, readOnly | ours, works,
			"Serves the HTTP endpoints over TLS, with the certificate of ssl.keystore.location or listener.name.http.ssl.keystore.location.",
		},
		{
			"http.tls.optional", Boolean, "false", nil, readOnly | ours, works,
			"With http.tls, also serves plain HTTP on the same port, so that clients can move to HTTPS one by one.",
		},
	}
}
