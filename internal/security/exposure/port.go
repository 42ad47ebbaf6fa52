// Package exposure describes what a node's ports offer, for operators. It decides and enforces nothing.
package exposure

// Nothing is [Port.Unauthenticated] of a port that requires credentials.
const Nothing = "nothing"

// Port describes one port of a node, in phrases that are short enough for the cells of a table.
type Port struct {
	Name           string `json:"name"`
	Address        string `json:"address"`
	Encryption     string `json:"encryption"`
	Authentication string `json:"authentication"`
	Serves         string `json:"serves"`
	// Unauthenticated says what a client without credentials can do, such as "nothing".
	Unauthenticated string `json:"unauthenticated"`
}
