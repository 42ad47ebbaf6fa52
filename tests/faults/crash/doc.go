// Package crash repeatedly kills a broker under load (kill -9) and simulates power loss on its disks. Every
// acknowledged record must survive, in order, and without duplicates if the producer is idempotent. BARNABAS_ROUNDS
// sets the number of rounds; CI runs 50 kills and a few power cuts.
package crash
