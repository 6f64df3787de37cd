package sse

// Keeper is the former name of KeyManager.
//
// Deprecated: Use KeyManager.
type Keeper = KeyManager

// Place is the former name of Location.
//
// Deprecated: Use Location.
type Place = Location
