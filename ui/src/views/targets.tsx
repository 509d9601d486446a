// PLACEHOLDER

export default function Targets() {
  return <h1>Targets</h1>;
}
