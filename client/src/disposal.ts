/** `AsyncDisposable` if the user's TypeScript settings know it, so that the client's types need no `lib`. */
export type Disposal = SymbolConstructor extends { readonly asyncDispose: infer Key extends symbol }
  ? { readonly [_ in Key]: () => Promise<void> }
  : object;
