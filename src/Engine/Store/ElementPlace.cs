namespace RaftKv.Engine.Store;

/// <summary>The place of an element within its record.</summary>
/// <param name="Before">Number of the record's elements before it.</param>
/// <param name="After">Number of those after it.</param>
public readonly record struct ElementPlace(int Before, int After);
