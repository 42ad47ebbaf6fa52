// Package mirror tests mirrors of real Kafka clusters, and the migration of applications through them.
package mirror
