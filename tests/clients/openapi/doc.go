// Package openapi sends requests that Schemathesis generates from the OpenAPI document of the HTTP API to a broker.
package openapi
