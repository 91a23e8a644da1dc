package config

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// Changes returns the keys that differ between a and b: those that a running daemon applies, and those that need a
// restart.
func Changes(a, b *Config) (applied, needRestart []string) {
	before := map[string]string{}
	flatten(reflect.ValueOf(*a), "", before)
	after := map[string]string{}
	flatten(reflect.ValueOf(*b), "", after)
	for path, value := range after {
		if before[path] == value {
			continue
		}
		k, _ := lookupKey(path)
		if k.Reload {
			applied = append(applied, path)
		} else {
			needRestart = append(needRestart, path)
		}
	}
	slices.Sort(applied)
	slices.Sort(needRestart)
	return applied, needRestart
}

// flatten formats every value below v, and stores it in into under its key's full path, such as combine.linger. path is
// the path of v itself. A list counts as one value.
func flatten(v reflect.Value, path string, into map[string]string) {
	if v.Kind() != reflect.Struct {
		into[strings.TrimPrefix(path, ".")] = fmt.Sprint(v.Interface())
		return
	}
	for field, value := range v.Fields() {
		flatten(value, path+"."+field.Tag.Get("yaml"), into)
	}
}
