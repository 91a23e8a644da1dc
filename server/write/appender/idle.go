package appender

import (
	"slices"
	"sync"
	"time"
)

// openObject is an object that has left the pool, with the usage that decides on its rotation.
type openObject struct {
	Object
	expiresAt time.Time
	appends   int
	length    int64
}

// idleObjects is a stack of objects that have room for more frames, and that have no append in progress. It closes an
// object that expires while it is idle. It is safe for concurrent use.
type idleObjects struct {
	// closeObject is called without mu, because it can block.
	closeObject func(*openObject)

	mu    sync.Mutex
	stack []idleObject
}

type idleObject struct {
	object *openObject
	expiry *time.Timer
}

// push takes over an object after an append.
func (s *idleObjects) push(object *openObject) {
	s.mu.Lock()
	defer s.mu.Unlock()
	expiry := time.AfterFunc(time.Until(object.expiresAt), func() {
		if s.remove(object) {
			s.closeObject(object)
		}
	})
	s.stack = append(s.stack, idleObject{object: object, expiry: expiry})
}

// pop removes the most recently used object, and returns it. It returns nil if there is none.
func (s *idleObjects) pop() *openObject {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.stack) == 0 {
		return nil
	}
	last := len(s.stack) - 1
	latest := s.stack[last]
	s.stack = slices.Delete(s.stack, last, last+1)
	latest.expiry.Stop()
	return latest.object
}

// remove takes an object off the stack. It reports false if pop has taken the object first.
func (s *idleObjects) remove(object *openObject) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.IndexFunc(s.stack, func(idle idleObject) bool { return idle.object == object })
	if i < 0 {
		return false
	}
	s.stack = slices.Delete(s.stack, i, i+1)
	return true
}

// closeAll closes the objects that are idle.
func (s *idleObjects) closeAll() {
	for object := s.pop(); object != nil; object = s.pop() {
		s.closeObject(object)
	}
}
