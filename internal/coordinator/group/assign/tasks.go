package assign

import (
	"cmp"
	"slices"
	"strings"
)

// Task is a unit of work of a streams group (KIP-1071): one partition of each source topic of a subtopology.
type Task struct {
	Subtopology string
	Partition   int32
}

// CompareTasks orders tasks by subtopology and partition.
func CompareTasks(a, b Task) int {
	return cmp.Or(strings.Compare(a.Subtopology, b.Subtopology), cmp.Compare(a.Partition, b.Partition))
}

// Tasks is a set of tasks, sorted by [CompareTasks]. It is immutable.
type Tasks []Task

// SortTasks turns a list of tasks into a set, in place.
func SortTasks(list []Task) Tasks {
	slices.SortFunc(list, CompareTasks)
	return slices.Compact(list)
}

// Index returns the position of a task, and whether the set has it.
func (s Tasks) Index(t Task) (int, bool) { return slices.BinarySearchFunc(s, t, CompareTasks) }

// Has reports whether the set has a task.
func (s Tasks) Has(t Task) bool {
	_, ok := s.Index(t)
	return ok
}

// Split returns the tasks for which test is true, and the others.
func (s Tasks) Split(test func(Task) bool) (yes, no Tasks) {
	for _, t := range s {
		if test(t) {
			yes = append(yes, t)
		} else {
			no = append(no, t)
		}
	}
	return yes, no
}

// BySubtopology calls each with the partitions of each subtopology, and the position of its first task.
func (s Tasks) BySubtopology(each func(subtopology string, partitions []int32, at int)) {
	for at := 0; at < len(s); {
		var partitions []int32
		for _, t := range s[at:] {
			if t.Subtopology != s[at].Subtopology {
				break
			}
			partitions = append(partitions, t.Partition)
		}
		each(s[at].Subtopology, partitions, at)
		at += len(partitions)
	}
}

// TaskAssignment is a member's tasks in each role.
type TaskAssignment struct{ Active, Standby Tasks }

// Equal reports whether two assignments have the same tasks in the same roles.
func (a TaskAssignment) Equal(b TaskAssignment) bool {
	return slices.Equal(a.Active, b.Active) && slices.Equal(a.Standby, b.Standby)
}

// Intersects reports whether two assignments have a task in the same role.
func (a TaskAssignment) Intersects(b TaskAssignment) bool {
	return slices.ContainsFunc(a.Active, b.Active.Has) || slices.ContainsFunc(a.Standby, b.Standby.Has)
}

// Contains reports whether a has all tasks of b, in the same roles.
func (a TaskAssignment) Contains(b TaskAssignment) bool {
	return !slices.ContainsFunc(b.Active, func(t Task) bool { return !a.Active.Has(t) }) &&
		!slices.ContainsFunc(b.Standby, func(t Task) bool { return !a.Standby.Has(t) })
}
