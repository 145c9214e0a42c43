/** A folder of a synced tree, and the path at which commands see it in their view. */
export interface ShownFolder {
  readonly folder: string;
  readonly path: string;
  /**
   * `path` is an extra path in this node's home. If no folder can be made there, the view leaves
   * this path out.
   */
  readonly isInHome?: true;
}
