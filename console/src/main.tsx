// The shared styles come first, so that a page's own can override them.
import './ui/styles.css';
import { render } from 'preact';
import { App } from './app.tsx';
import { trustOwnScripts } from './shell/trusted-types.ts';

trustOwnScripts();
render(<App />, document.body);
