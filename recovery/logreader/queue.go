package logreader

import "container/heap"

// queue is a priority queue. The order of its items must not change while they are in it.
type queue[T any] struct {
	items    []T
	isBefore func(a, b T) bool
}

func (q *queue[T]) add(item T) { heap.Push(q, item) }

// first returns the first item of a queue that is not empty, and removeFirst also removes it.
func (q *queue[T]) first() T { return q.items[0] }

func (q *queue[T]) removeFirst() T {
	first := q.first()
	heap.Pop(q)
	return first
}

// These methods implement heap.Interface.

func (q *queue[T]) Len() int           { return len(q.items) }
func (q *queue[T]) Less(i, j int) bool { return q.isBefore(q.items[i], q.items[j]) }
func (q *queue[T]) Swap(i, j int)      { q.items[i], q.items[j] = q.items[j], q.items[i] }
func (q *queue[T]) Push(item any)      { q.items = append(q.items, item.(T)) }

func (q *queue[T]) Pop() any {
	q.items = q.items[:len(q.items)-1]
	return nil // removeFirst has the item already.
}
