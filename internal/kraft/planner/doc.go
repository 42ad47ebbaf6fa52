// Package planner decides where replicas, leaders and voters belong. [Plan] takes a description of a cluster and returns
// the next moves with their reasons. It is pure and knows neither the metadata image nor the client, so the controller
// and the commands share it, and the commands also use it with Kafka. [Placer] applies its goals to new partitions.
//
// The goals, in order of priority:
//
//  1. Restore lost redundancy.
//  2. Never fill a disk, and empty drained nodes.
//  3. Spread replicas and voters over racks, and keep leaders in their preferred racks.
//  4. Give each node and each disk its share of replicas, bytes, traffic and leaders.
//
// Plans end. A node's share does not depend on where the replicas are. A move for goal 4 must bring one measure closer
// to its tolerance band without taking an earlier measure further from its own, so no sequence of moves is a cycle.
package planner
