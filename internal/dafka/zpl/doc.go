// Package zpl reads ZPL (ZeroMQ RFC 4), the configuration format of Dafka nodes. It handles names,
// values and nesting, and must not interpret any name.
//
//	#   A comment.
//	beacon
//	    pub_address = tcp://127.0.0.1:5557     # A comment, too.
//	    sub_address = "tcp://127.0.0.1:5556"
//
// Each level is indented by four spaces. A name may repeat; lookups return the first match.
package zpl
