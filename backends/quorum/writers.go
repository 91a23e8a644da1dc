package quorum

import "sync"

// writers tracks a Bucket's writers by object name, each until its last goroutine exits.
type writers struct {
	mu     sync.Mutex
	byName map[string]*writer
}

// add adds w, unless the name has a writer: two concurrent Creates in one process could split the zones so that neither
// gets a quorum.
func (ws *writers) add(w *writer) bool {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if ws.byName[w.name] != nil {
		return false
	}
	if ws.byName == nil {
		ws.byName = make(map[string]*writer)
	}
	ws.byName[w.name] = w
	return true
}

func (ws *writers) remove(w *writer) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if ws.byName[w.name] == w {
		delete(ws.byName, w.name)
	}
}

func (ws *writers) get(name string) *writer {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	return ws.byName[name]
}
